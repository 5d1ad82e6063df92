# The site `inherited-apps`: what runs in the guests of `inherited`. The keys are those of a guest.
# The first service of a guest is its application. Each guest also has SSH, unless it says otherwise.

firewall:
  ssh: false
  services: {webgui: [443/https]}
dc1: &domain-controller
  ssh: false
  services:
    ntds: [389/ldap, 636/tls, 88/other]
    dns: [53/dns]
    lanmanserver: [445/smb]
    termservice: [3389/rdp]
dc2: *domain-controller
erp-db:
  services: {postgresql: [5432/postgres]}
erp-app:
  services: {erp: [8080/http], nginx: [443/https]}
files:
  services: {smbd: [445/smb]}

# No port of its application can be probed without harm.
lis:
  services: {mariadb: [3306/mysql], mirth: [2575/hl7]}
pacs:
  services: {orthanc: [8080/http, 104/dicom, 11112/dicom]}

# A desktop program, which people use over RDP. Windows listens for SMB by default.
billing:
  ssh: false
  services: {termservice: [3389/rdp], lanmanserver: [445/smb]}

# Its web server shows a static start page. The application is at /apotek, and can die on its own.
pharmacy:
  services: {apotek: [9901/http], apache2: [80/http/apotek]}
mail:
  services: {postfix: [25/smtp, 587/smtp], dovecot: [143/imap, 993/tls]}
pbx:
  services: {apache2: [80/http], asterisk: [5060/other]}
cctv:
  services: {recorder: [80/http, 554/other]}

# Its node_exporter has the port of printers.
zabbix:
  services: {apache2: [80/http], zabbix-server: [10051/other], node-exporter: [9100/http]}

# Its application runs in Docker.
intranet:
  services: {docker: [80/http]}
  reports: {docker0: 172.17.0.1/16}
booking:
  services: {nginx: [443/https, 80/http], redis-server: [6379/redis]}
old-his:
  ssh: false
  services: {termservice: [3389/rdp]}
test:
  services: {nginx: [80/http]}
dns:
  services: {unbound: [53/dns]}
wiki:
  services: {apache2: [80/http]}
print:
  services: {cups: [631/http], p910nd: [9100/printer]}
proxy:
  services: {nginx: [443/https, 80/http]}
helpdesk:
  services: {apache2: [443/https]}
unifi:
  services: {unifi: [8443/https, 8080/http]}
