subdir('requests')
subdir('cluster')
subdir('loop')
