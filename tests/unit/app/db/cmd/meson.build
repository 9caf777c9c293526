golden_commands = '-DGOLDEN_COMMANDS="@0@"'.format(
  meson.project_source_root() / 'tests/golden/commands/redis-7.0.15.txt')

# One program for each, named without its folder.
foreach path : [
  'admin/command', 'admin/command_docs',
  'admin/info', 'admin/reply_cache', 'command_table', 'limits', 'newer_commands',
  'replies', 'reply_memory', 'scripts/function', 'scripts/scripting', 'values/bits', 'values/geo',
  'values/hash_times', 'values/hll', 'values/key', 'values/large_values', 'values/migrate',
  'values/rdb_value', 'values/stream', 'values/transfer', 'values/value_forms']
  name = fs.name(path)
  test('unit/' + name,
    executable('test_' + name, fs.parent(path) / 'test_' + name + '.c',
      override_options: quick, dependencies: [cmd_dep, check], c_args: march + golden_rdb + [golden_commands]),
    suite: 'unit', protocol: 'exitcode', timeout: 60)
endforeach

test('unit/locked_keys',
  executable('test_locked_keys', 'test_locked_keys.c', dependencies: [checked_cmd_dep, check], c_args: march),
  suite: 'unit', protocol: 'exitcode', timeout: 120)

# It measures work, and would take 100 s under a sanitizer. CI runs this suite without one.
if get_option('b_sanitize') == 'none'
  test('sim/growth',
    executable('test_growth', 'test_growth.c',
      override_options: quick, dependencies: [cmd_dep, check], c_args: march),
    suite: 'sim', protocol: 'exitcode', timeout: 300, env: ['CK_TIMEOUT_MULTIPLIER=2'])
endif
