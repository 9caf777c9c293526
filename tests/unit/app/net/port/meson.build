foreach name : ['flows', 'lazy_pool', 'port_plan', 'port_watch', 'profile', 'vhost', 'vlan', 'xdp']
  test('unit/' + name,
    executable('test_' + name, 'test_' + name + '.c', include_directories: root, override_options: quick, dependencies: [port_dep, check],
      c_args: dpdk_args + ['-DDRIVERS_CONFIG="' + meson.project_source_root() / 'drivers-config"']),
    suite: 'unit', protocol: 'exitcode', timeout: 60)
endforeach

# A device that refuses: the test's functions stand between rss.c and DPDK.
between = []
foreach name : ['info_get', 'rss_hash_update', 'rss_hash_conf_get', 'rss_reta_update', 'rss_reta_query']
  between += '-Wl,--wrap=rte_eth_dev_' + name
endforeach
without_gfni = cc.get_supported_arguments('-mno-gfni') # rte_thash.h would need more than our immintrin.h
test('unit/rss',
  executable('test_rss', 'test_rss.c', include_directories: root, override_options: quick, dependencies: [port_dep, tcp_dep, check],
    c_args: dpdk_args + without_gfni, link_args: between),
  suite: 'unit', protocol: 'exitcode', timeout: 60)
between = []
foreach name : ['flow_isolate', 'flow_create', 'eth_dev_start', 'eth_rx_queue_setup', 'eth_tx_queue_setup']
  between += '-Wl,--wrap=rte_' + name
endforeach
test('unit/port',
  executable('test_port', 'test_port.c', include_directories: root, override_options: quick, dependencies: [port_dep, check],
    c_args: dpdk_args, link_args: between),
  suite: 'unit', protocol: 'exitcode', timeout: 60)
