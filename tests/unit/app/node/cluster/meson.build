wrapped = {'bus': '-Wl,--wrap=gate_on_connect,--wrap=gate_on_frame,--wrap=gate_must_wait',
  'gate': '-Wl,--wrap=log_warning', 'original': '-Wl,--wrap=log_warning', 'publish': '-Wl,--wrap=slot_table_set'}
foreach name : ['bus', 'deferred_effects', 'gate', 'link_state', 'original', 'publish', 'replies', 'settings', 'timeline']
  test('unit/control_' + name,
    executable('test_control_' + name, 'test_' + name + '.c', include_directories: root,
      link_args: wrapped.get(name, []),
      override_options: quick, dependencies: [dpdk, cluster_dep, node_cluster_dep, store_dep, jemalloc, check], c_args: dpdk_args),
    suite: 'unit', protocol: 'exitcode', timeout: 60)
endforeach
