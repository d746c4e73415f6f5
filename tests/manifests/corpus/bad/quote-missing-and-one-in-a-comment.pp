web { 'shop':
  a => "x
  b => # "
