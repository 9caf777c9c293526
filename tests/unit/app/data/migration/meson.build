# The pure parts of app/data/migration, compiled into their tests.
migration_parts = {
  'export_states': ['export/states.c'],
  'export_filter': ['export/filter.c', 'export/spool.c'],
  'import_apply': ['import/apply.c'],
  'import_progress': ['import/progress.c'],
  'migration_jobs': ['job.c', 'ranges.c'],
  'trim': ['trim.c'],
}
foreach name, parts : migration_parts
  sources = files('test_' + name + '.c')
  foreach part : parts
    sources += files('../../../../../app/data/migration/' + part)
  endforeach
  test('unit/' + name,
    executable('test_' + name, sources, include_directories: root, override_options: quick,
      dependencies: [checked_cmd_dep, check], c_args: march),
    suite: 'unit', protocol: 'exitcode', timeout: 60)
endforeach
