foreach name : ['address', 'assert', 'bytes', 'copy', 'crc16', 'crc64', 'decimal', 'glob', 'number', 'prng', 'sha1', 'sha256', 'siphash', 'sort', 'wheel']
  test('unit/' + name,
    executable('test_' + name, 'test_' + name + '.c', override_options: quick, dependencies: [proto_dep, check], c_args: march),
    suite: 'unit', protocol: 'exitcode', timeout: 60)
endforeach
