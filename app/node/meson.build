subdir('requests')
subdir('cluster')
subdir('wire')
subdir('loop')
