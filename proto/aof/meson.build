proto_aof_sources = files(
  'checksum.c',
  'claim.c',
  'encoder.c',
  'manifest.c',
  'rebuild.c',
  'scanner.c',
)
