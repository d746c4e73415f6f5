type: below
roles:
  one: {count: 1.., min_instances: 2}
  two: {count: 1, min_instances: 1}
  three: {count: 3.., min_instances: many}
  four: {count: 1, max_attempts: 0}
  five: {count: 1, max_attempts: 3}
