- hosts: all
  tasks:
    - shell: echo 1 > /etc/version
