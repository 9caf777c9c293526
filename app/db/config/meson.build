config_lib = static_library('config',
  files('config.c', 'config_lines.c', 'config_networks.c', 'config_rewrite.c', 'config_special.c', 'config_table.c',
    'config_text.c', 'config_value.c', 'notify_classes.c', 'passwords.c', 'ports.c', 'proc_title.c',
    'replica_set.c', 'save_points.c', 'set_settings.c', 'slot_metrics.c'),
  include_directories: root,
  dependencies: [proto_dep, store_dep],
  c_args: [march, whole])
config_dep = declare_dependency(link_with: config_lib, dependencies: [proto_dep, store_dep])
