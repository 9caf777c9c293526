# The operator's programs. app/packaging has their man pages.
data = get_option('datadir')
install_data('pollis_client.py', 'pollis_tool.py', install_dir: data / 'pollis')
install_data('monitoring/alerts.yml', 'monitoring/info.lua', install_dir: data / 'pollis/monitoring')
install_data('monitoring/pollis-status', install_dir: data / 'pollis/monitoring', install_mode: 'rwxr-xr-x')
install_symlink('pollis-status', install_dir: get_option('bindir'),
  pointing_to: get_option('prefix') / data / 'pollis/monitoring/pollis-status')
foreach module : ['__init__', 'contents', 'files', 'keys', 'loader', 'recover', 'relay', 'report', 'restore', 'save', 'serving', 'shards', 'snapshot', 'target', 'verify']
  install_data('pollis_backup' / module + '.py', install_dir: data / 'pollis/pollis_backup')
endforeach
install_data('pollis_backup/pollis-backup', install_dir: data / 'pollis/pollis_backup', install_mode: 'rwxr-xr-x')
install_symlink('pollis-backup', install_dir: get_option('bindir'),
  pointing_to: get_option('prefix') / data / 'pollis/pollis_backup/pollis-backup')
foreach module : ['__init__', 'acl', 'balance', 'conditions', 'create', 'directives', 'job', 'joining', 'leaving', 'mover', 'node', 'passwords',
  'placement', 'replicas', 'rollout', 'shards', 'survey', 'users', 'weights']
  install_data('pollis_cluster' / module + '.py', install_dir: data / 'pollis/pollis_cluster')
endforeach
install_data('pollis_cluster/pollis-cluster', install_dir: data / 'pollis/pollis_cluster', install_mode: 'rwxr-xr-x')
install_symlink('pollis-cluster', install_dir: get_option('bindir'),
  pointing_to: get_option('prefix') / data / 'pollis/pollis_cluster/pollis-cluster')
foreach module : ['__init__', 'node', 'offloads', 'peer', 'report', 'series', 'shard']
  install_data('pollis_report' / module + '.py', install_dir: data / 'pollis/pollis_report')
endforeach
foreach tool : ['hugepages', 'capture', 'slots', '../../scripts/report']
  install_data(tool, rename: 'pollis-' + tool.split('/')[-1], install_dir: get_option('sbindir'), install_mode: 'rwxr-xr-x')
endforeach
