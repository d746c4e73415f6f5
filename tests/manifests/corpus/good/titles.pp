# Empty and nested title lists, empty bodies, and trailing ';' and ','.
web { []: ensure => running }
web { [['a'], [['b', "c"]]]: ensure => running, ; }
web { ['d',]: ensure => running; ['e', 'f',]: ; }
$more = ['g', 'h']
web { $more: }
web { "${more}": }
::web { 'i': }
