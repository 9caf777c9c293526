subdir('stream')
subdir('persist')
subdir('repl')
subdir('migration')
