# Everything here passes without root, hugepages and a NIC, and needs no Python package.
# The live tests are run by pytest.
subdir('unit')
subdir('pkt')
subdir('sim')
subdir('stress')
subdir('scenario')
subdir('fuzz')
subdir('diff')
subdir('bench')
