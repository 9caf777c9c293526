golden_scripts = '-DGOLDEN_SCRIPTS="' + meson.project_source_root() / 'tests/golden/scripts/redis-7.0.15.txt' + '"'
foreach name : ['boundaries', 'declared_keys', 'first_line', 'lib_cmsgpack', 'lib_string', 'library', 'script_cache', 'scripts_of_redis', 'short_script']
  test('unit/' + name,
    executable('test_' + name, 'test_' + name + '.c', override_options: quick, dependencies: [script_dep, check],
      c_args: march + golden_scripts),
    suite: 'unit', protocol: 'exitcode', timeout: 60)
endforeach

# A reply at the real VALUES_MAX takes seconds to write.
test('unit/interpreter',
  executable('test_interpreter', 'test_interpreter.c', '../../../../../app/db/script/replies.c', override_options: quick,
    dependencies: [script_dep, check], c_args: march + ['-DVALUES_MAX=10000u']),
  suite: 'unit', protocol: 'exitcode', timeout: 60)
