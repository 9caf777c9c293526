export_files = files('changes.c', 'channel.c', 'export.c', 'filter.c', 'grant.c', 'hold.c',
  'requests.c', 'sender.c', 'spool.c', 'states.c', 'target.c')
