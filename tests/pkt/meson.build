# Scripts of segments, one test per file. states.inc holds the constructors that the scripts use.
pkt = executable('pkt', files('pkt.c'), dependencies: proto_dep, c_args: march)
foreach name : ['ack', 'attacks', 'close', 'ecn', 'frto', 'keepalive', 'open', 'overlap', 'path', 'patience', 'reset', 'retransmit', 'sack', 'states', 'time_wait', 'timestamps', 'tune', 'window']
  test('pkt/' + name, pkt, args: files('states.inc', name + '.pkt'), suite: 'pkt', timeout: 60)
endforeach
test('pkt/requirements', find_program('python3'), args: files('requirements.py'), suite: 'pkt')

# Scripts of frames, against a whole stack. hosts.inc names its addresses and the common headers.
if dpdk.found()
  pkt_host = executable('pkt_host', files('host.c'), include_directories: root,
    dependencies: [dpdk, proto_dep, tcp_dep], c_args: dpdk_args)
  foreach name : ['fragments', 'ipv6', 'link', 'nd']
    test('pkt/' + name, pkt_host, args: files('hosts.inc', name + '.pkt'), suite: 'pkt', timeout: 60)
  endforeach
endif
