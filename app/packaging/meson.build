# What an operator needs beside the program. Nothing here is written over a configuration that is in use: pollis.conf goes to share/pollis.
data = get_option('datadir')
paths = configuration_data({'bindir': get_option('prefix') / get_option('bindir'),
  'datadir': get_option('prefix') / data})
configure_file(input: 'pollis.service.in', output: 'pollis.service', configuration: paths,
  install_dir: get_option('unitdir') != '' ? get_option('unitdir') : get_option('prefix') / 'lib/systemd/system')
foreach name : ['vfio.conf', 'service_address.conf']
  configure_file(input: 'systemd' / name + '.in', output: name, configuration: paths,
    install_dir: data / 'pollis/systemd')
endforeach
install_data('systemd/af_xdp.conf', 'systemd/net_af_xdp.conf', 'systemd/uio.conf', install_dir: data / 'pollis/systemd')
install_data('systemd/grant-vfio', 'systemd/prepare-service-address', install_dir: data / 'pollis/systemd', install_mode: 'rwxr-xr-x')
install_data('container/entrypoint', 'container/probe', install_dir: data / 'pollis/container', install_mode: 'rwxr-xr-x')
install_data('container/statefulset.yaml', 'container/statefulset-shared.yaml', 'container/replica-set.yaml', install_dir: data / 'pollis/container')
install_data('pollis.conf', 'haproxy.cfg', install_dir: data / 'pollis')
install_man('pollis.1', 'pollis-backup.1', 'pollis-cluster.1', 'pollis-status.1', 'pollis-bench.1', 'pollis-hugepages.8', 'pollis-capture.8', 'pollis-report.8', 'pollis-slots.8')
run_target('package', command: files('../../scripts/package'))
