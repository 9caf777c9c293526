# A server is tested with the real commands, through the fixtures of ../cmd.
foreach name : [
  'blocked_client', 'counted_memory',
  'databases', 'expiry', 'feed', 'feed_group', 'group', 'hot_keys', 'latency', 'locks', 'memory',
  'notify', 'own_times', 'pause', 'pubsub', 'redirect', 'refuse', 'replay_reader', 'server', 'session_wait',
  'stops', 'text', 'timing', 'transaction', 'turn']
  test('unit/' + name,
    executable('test_' + name, 'test_' + name + '.c',
      override_options: quick, dependencies: [cmd_dep, check], c_args: march + golden_rdb + [golden_commands]),
    suite: 'unit', protocol: 'exitcode', timeout: 60)
endforeach

foreach name : ['access', 'users']
  test('unit/' + name,
    executable('test_' + name, 'test_' + name + '.c',
      override_options: quick, dependencies: [cmd_dep, check],
      c_args: march + ['-DGOLDEN_ACL="@0@"'.format(meson.project_source_root() / 'tests/golden/acl/pollis.acl')]),
    suite: 'unit', protocol: 'exitcode', timeout: 120)
endforeach

# It forks thousands of times, which is slow under a sanitizer. CI runs this suite without one.
if get_option('b_sanitize') == 'none'
  test('sim/allocations',
    executable('test_allocations', 'test_allocations.c',
      override_options: quick, dependencies: [cmd_dep, check], c_args: march),
    suite: ['sim', 'full'], protocol: 'exitcode', timeout: 120, env: ['CK_TIMEOUT_MULTIPLIER=30'])
endif
