import_files = files('apply.c', 'commands.c', 'import.c', 'inherit.c', 'life.c', 'progress.c', 'run.c',
  'take.c')
