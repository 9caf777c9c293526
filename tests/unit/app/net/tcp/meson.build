foreach name : ['budget', 'coalescing', 'conn', 'cork', 'fair', 'final_resets', 'flood', 'impair', 'ipv6_offload', 'neighbours', 'offload', 'owner', 'pressure', 'reassembly', 'recent', 'resend', 'runs', 'segmentation', 'sources', 'stack']
  test('unit/net_' + name,
    executable('test_net_' + name, 'test_' + name + '.c', include_directories: root,
      override_options: quick, dependencies: [dpdk, proto_dep, tcp_dep, check], c_args: dpdk_args),
    suite: 'unit', protocol: 'exitcode', timeout: 60)
endforeach
