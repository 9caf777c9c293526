# What an operator needs beside the program. Nothing here is written over a configuration that is in use: pollis.conf goes to share/pollis.
data = get_option('datadir')
paths = configuration_data({'bindir': get_option('prefix') / get_option('bindir'),
  'datadir': get_option('prefix') / data})
configure_file(input: 'pollis.service.in', output: 'pollis.service', configuration: paths,
  install_dir: get_option('unitdir') != '' ? get_option('unitdir') : get_option('prefix') / 'lib/systemd/system')
configure_file(input: 'systemd/vfio.conf.in', output: 'vfio.conf', configuration: paths,
  install_dir: data / 'pollis/systemd')
install_data('systemd/af_xdp.conf', 'systemd/net_af_xdp.conf', 'systemd/uio.conf', install_dir: data / 'pollis/systemd')
install_data('systemd/grant-vfio', install_dir: data / 'pollis/systemd', install_mode: 'rwxr-xr-x')
install_data('container/entrypoint', 'container/probe', install_dir: data / 'pollis/container', install_mode: 'rwxr-xr-x')
install_data('container/statefulset.yaml', 'container/statefulset-shared.yaml', install_dir: data / 'pollis/container')
install_data('pollis.conf', 'pollis_client.py', 'pollis_tool.py', install_dir: data / 'pollis')
install_data('monitoring/alerts.yml', 'monitoring/info.lua', install_dir: data / 'pollis/monitoring')
install_data('monitoring/pollis-status', install_dir: data / 'pollis/monitoring', install_mode: 'rwxr-xr-x')
install_symlink('pollis-status', install_dir: get_option('bindir'),
  pointing_to: get_option('prefix') / data / 'pollis/monitoring/pollis-status')
foreach module : ['__init__', 'contents', 'files', 'loader', 'relay', 'report', 'restore', 'save', 'serving', 'shards', 'snapshot', 'target', 'verify']
  install_data('pollis_backup' / module + '.py', install_dir: data / 'pollis/pollis_backup')
endforeach
install_data('pollis_backup/pollis-backup', install_dir: data / 'pollis/pollis_backup', install_mode: 'rwxr-xr-x')
install_symlink('pollis-backup', install_dir: get_option('bindir'),
  pointing_to: get_option('prefix') / data / 'pollis/pollis_backup/pollis-backup')
foreach module : ['__init__', 'node', 'offloads', 'peer', 'report', 'series', 'shard']
  install_data('pollis_report' / module + '.py', install_dir: data / 'pollis/pollis_report')
endforeach
install_man('pollis.1', 'pollis-backup.1', 'pollis-status.1', 'pollis-bench.1', 'pollis-hugepages.8', 'pollis-capture.8', 'pollis-report.8', 'pollis-slots.8')
foreach tool : ['../tools/hugepages', '../tools/capture', '../tools/slots', '../../scripts/report']
  install_data(tool, rename: 'pollis-' + tool.split('/')[-1], install_dir: get_option('sbindir'), install_mode: 'rwxr-xr-x')
endforeach
run_target('package', command: files('../../scripts/package'))
