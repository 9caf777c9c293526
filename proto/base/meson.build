proto_base_sources = files(
  'address.c',
  'assert.c',
  'copy.c',
  'crc16.c',
  'crc64.c',
  'decimal.c',
  'glob.c',
  'networks.c',
  'number.c',
  'prng.c',
  'sha1.c',
  'sha256.c',
  'siphash.c',
  'sort.c',
  'wheel.c',
)
libmd = dependency('libmd')
