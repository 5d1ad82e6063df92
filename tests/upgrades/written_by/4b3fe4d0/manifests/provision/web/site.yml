# Installs a small stand-in for the hospital's web applications. Replace it with your own playbook.
- hosts: all
  gather_facts: false
  tasks:
    - name: Install the application and its service
      ansible.builtin.copy:
        src: "{{ item | basename }}"
        dest: "{{ item }}"
        mode: "0644"
      loop: [/opt/app.py, /etc/systemd/system/app.service]
      register: installed

    - name: Run the application
      ansible.builtin.systemd:
        name: app
        enabled: true
        daemon_reload: "{{ installed.changed }}"
        state: "{{ 'restarted' if installed.changed else 'started' }}"
