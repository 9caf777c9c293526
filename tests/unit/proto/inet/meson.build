inet_tests = ['arp', 'checksum', 'icmp', 'options', 'packet', 'routes', 'service_frames', 'toeplitz']

# The machines of one connection.
inet_tests += ['scoreboard', 'cc', 'cookie', 'isn', 'ranges', 'rtt', 'tcp', 'tcp_recover', 'tcp_recovery', 'tcp_state', 'tcp_time_wait', 'tcp_timer']

foreach name : inet_tests
  test('unit/' + name,
    executable('test_' + name, 'test_' + name + '.c', override_options: quick, dependencies: [proto_dep, check], c_args: march),
    suite: 'unit', protocol: 'exitcode', timeout: 60)
endforeach
