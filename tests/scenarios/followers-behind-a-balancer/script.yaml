base: balanced
transcript: short
slow: a template is built twice, and eight guests are created
until: 2600
expect: {ready: 5, sent: {"POST */shutdown": 4}}
