proto_aof_sources = files(
  'checksum.c',
  'encoder.c',
  'manifest.c',
  'scanner.c',
)
