web:
  a: {ensure: running}
---
web:
  a: {ensure: stopped}
