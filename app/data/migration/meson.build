subdir('export')
subdir('import')

migration_lib = static_library('migration',
  files('address_check.c', 'checks.c', 'commands.c', 'job.c', 'migration.c', 'own_replicas.c', 'partner.c',
    'ranges.c', 'trim.c', 'waits.c') + export_files + import_files,
  include_directories: root,
  dependencies: [dpdk, proto_dep, store_dep, cmd_dep, sys_dep, tcp_dep, repl_dep],
  c_args: dpdk_args + whole)
migration_dep = declare_dependency(link_with: migration_lib, dependencies: [repl_dep])
