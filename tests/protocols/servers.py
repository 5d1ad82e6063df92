"""Say how each server starts, and how its real client logs in. Limits and logs are the defaults."""

from dataclasses import dataclass

from qlop.model.guest.health import HttpCheck, ProtocolCheck
from qlop.model.guest.protocols import PROTOCOLS, Protocol
from tests.protocols.machine import CLIENT, SERVER


@dataclass(frozen=True, kw_only=True)
class Server:
    check: ProtocolCheck | HttpCheck
    start: str
    login: str
    """A script that succeeds if the server has served it."""
    logged: tuple[str, ...] = ()
    """A part of each line that one check adds to the log. The manual shows them."""
    lines_max: int = 0
    """For a server with more lines than ``logged`` has."""


def check_of(protocol: Protocol, **keys) -> ProtocolCheck:
    return ProtocolCheck(protocol=protocol, port=PROTOCOLS[protocol].port, **keys)


_NGINX = """
mkdir -p www
seq 20000 >www/index.html
echo Welcome >>www/index.html
cat >nginx.conf <<END
pid /run/nginx.pid;
error_log stderr;
events {}
http {
    access_log /mnt/log;
    server {
        listen 80;
        listen 443 ssl;
        ssl_certificate /mnt/server.pem;
        ssl_certificate_key /mnt/server.pem;
        root /mnt/www;
        ssi on;  # The page then comes in chunks.
    }
}
END
mount -t tmpfs none /var/lib/nginx
exec nginx -c /mnt/nginx.conf -g 'daemon off;'
"""
_CURL = f"curl -fsS --cacert ca.pem https://{SERVER}/ | grep Welcome"

_SSHD = f"""
mkdir /run/sshd
ssh-keygen -q -t ed25519 -N '' -f host_key
ssh-keygen -q -t ed25519 -N '' -f key
printf 'HostKey /mnt/host_key\\nAuthorizedKeysFile /mnt/key.pub\\nStrictModes no\\n' >sshd.conf
echo 'root:*:1::::::' >shadow
mount --bind shadow /etc/shadow
# OpenSSH 9.8 blocks an address that connects more often than once a second, as this test does.
exempt='PerSourcePenaltyExemptList {CLIENT}'
if /usr/sbin/sshd -t -f sshd.conf -o "$exempt" 2>/dev/null; then echo "$exempt" >>sshd.conf; fi
exec /usr/sbin/sshd -D -e -f sshd.conf
"""

_POSTFIX = """
mkdir -p etc /run/queue
cp /usr/share/postfix/master.cf.dist etc/master.cf
cp /etc/postfix/postfix-files /etc/postfix/postfix-script /etc/postfix/post-install etc/ || true
mkdir etc/postfix-files.d etc/dynamicmaps.cf.d
touch etc/dynamicmaps.cf
mount --bind etc /etc/postfix
cat >etc/main.cf <<END
compatibility_level = 3.6
myhostname = server.test
inet_protocols = ipv4
queue_directory = /run/queue
data_directory = /run/data
maillog_file = /mnt/log
maillog_file_prefixes = /mnt
alias_maps =
local_recipient_maps =
local_transport = discard
END
postconf -F '*/*/chroot = n'
touch -d '1 minute ago' etc/*.cf  # Postfix waits until a new file has settled.
exec postfix start-fg
"""

_DOVECOT = """
mkdir -m 777 /run/mail
cat >dovecot.conf <<END
protocols = imap
listen = *
log_path = /mnt/log
state_dir = /run/dovecot-state
ssl = no
first_valid_uid = 1
END
if dovecot --version | grep -q '^2\\.3'; then
    cat >>dovecot.conf <<END
disable_plaintext_auth = no
mail_location = maildir:/run/mail/box
passdb {
  driver = static
  args = password=secret
}
userdb {
  driver = static
  args = uid=nobody gid=nogroup home=/run/mail
}
END
else
    sed -i '1i dovecot_config_version = 2.4.0\\ndovecot_storage_version = 2.4.0' dovecot.conf
    cat >>dovecot.conf <<END
auth_allow_cleartext = yes
mail_driver = maildir
mail_path = /run/mail/box
mail_uid = nobody
mail_gid = nogroup
passdb static {
  password = secret
}
END
fi
exec dovecot -F -c /mnt/dovecot.conf
"""

_UNBOUND = """
cat >unbound.conf <<END
server:
    interface: 192.0.2.10
    access-control: 192.0.2.0/24 allow
    directory: /mnt
    chroot: ""
    pidfile: ""
    use-syslog: no
    local-zone: "site.test." static
    local-data: "wiki.site.test. A 192.0.2.80"
    local-data: "six.site.test. AAAA 2001:db8::1"
END
exec unbound -d -c /mnt/unbound.conf
"""

_SLAPD = """
mkdir /run/ldap
cat >slapd.conf <<END
include /etc/ldap/schema/core.schema
disallow bind_anon
database ldif
directory /run/ldap
suffix dc=test
rootdn cn=admin,dc=test
rootpw secret
END
ulimit -n 1024  # slapd reserves memory for each file that it may open.
exec slapd -d none -f slapd.conf -h ldap:///
"""

_POSTGRES = """
bin=$(ls -d /usr/lib/postgresql/*/bin | tail -n 1)
install -d -o postgres /run/postgresql /run/data
install -o postgres -m 600 server.pem /run/server.pem
echo secret >password
as_postgres="setpriv --reuid postgres --regid postgres --clear-groups"
$as_postgres "$bin/initdb" --no-sync -D /run/data --pwfile password -A scram-sha-256 >/dev/null
echo 'host postgres postgres all scram-sha-256' >>/run/data/pg_hba.conf
exec $as_postgres "$bin/postgres" -D /run/data -h '*' -c ssl={ssl} \\
    -c ssl_cert_file=/run/server.pem -c ssl_key_file=/run/server.pem
"""
_PSQL = f"PGPASSWORD=secret psql -h {SERVER} -U postgres -c 'SELECT 1'"

_SAMBA = """
mount -t tmpfs -o mode=755 none /var/lib/samba
mkdir -p /var/lib/samba/private /var/log/samba /var/cache/samba /run/samba share
printf '[global]\\nload printers = no\\n[share]\\npath = /mnt/share\\n' >smb.conf
printf 'secret\\nsecret\\n' | smbpasswd -c smb.conf -s -a root
exec smbd --foreground --no-process-group --debug-stdout -s smb.conf
"""

_XRDP = """
mkdir -p /run/xrdp
sed -e 's|^LogFile=.*|LogFile=/mnt/log|; s|^EnableSyslog=.*|EnableSyslog=false|' \\
    -e 's|^certificate=.*|certificate=/mnt/server.pem|; s|^key_file=.*|key_file=/mnt/server.pem|' \\
    -e 's|^port=3389|port=tcp://:3389|' \\
    /etc/xrdp/xrdp.ini >xrdp.ini
exec xrdp --nodaemon --config /mnt/xrdp.ini
"""

SERVERS = {
    "tls": Server(check=check_of(Protocol.TLS), start=_NGINX, login=_CURL),
    "http": Server(
        check=HttpCheck(port=80, contains="Welcome"),
        start=_NGINX,
        login=_CURL,
        logged=("GET / HTTP/1.1",),
    ),
    "https": Server(
        check=HttpCheck(port=443, scheme="https", contains="Welcome"),
        start=_NGINX,
        login=_CURL,
        logged=("GET / HTTP/1.1",),
    ),
    "ssh": Server(
        check=check_of(Protocol.SSH),
        start=_SSHD,
        login="ssh -F none -i key -o BatchMode=yes -o StrictHostKeyChecking=no"
        f" -o UserKnownHostsFile=/dev/null root@{SERVER} true",
        logged=("Connection closed by",),
    ),
    "smtp": Server(
        check=check_of(Protocol.SMTP),
        start=_POSTFIX,
        login=f"echo Hello | curl -sS smtp://{SERVER}/qlop.test --mail-from a@qlop.test"
        " --mail-rcpt root@server.test -T -",
        logged=(": connect from", "quit=1 commands=1"),
    ),
    "imap": Server(
        check=check_of(Protocol.IMAP),
        start=_DOVECOT,
        login=f"curl -sS -u anna:secret imap://{SERVER}/ | grep INBOX",
        logged=("no auth attempts",),
    ),
    "dns": Server(
        check=check_of(Protocol.DNS),
        start=_UNBOUND,
        login=f"dig +short +tries=1 @{SERVER} wiki.site.test | grep 192.0.2.80",
    ),
    "ldap": Server(
        check=check_of(Protocol.LDAP),
        start=_SLAPD,
        login=f"ldapwhoami -x -H ldap://{SERVER} -D cn=admin,dc=test -w secret",
    ),
    "redis": Server(
        check=check_of(Protocol.REDIS),
        start="exec redis-server --requirepass secret --save ''",
        login=f"redis-cli -h {SERVER} -a secret set key value | grep OK",
    ),
    "postgres": Server(
        check=check_of(Protocol.POSTGRES), start=_POSTGRES.format(ssl="on"), login=_PSQL
    ),
    "postgres-without-tls": Server(
        check=check_of(Protocol.POSTGRES), start=_POSTGRES.format(ssl="off"), login=_PSQL
    ),
    "smb": Server(
        check=check_of(Protocol.SMB),
        start=_SAMBA,
        login=f"smbclient -s /dev/null //{SERVER}/share -U root%secret -c ls",
    ),
    "rdp": Server(
        check=check_of(Protocol.RDP),
        start=_XRDP,
        login="xvfb-run -a $(command -v xfreerdp3 || echo xfreerdp)"
        f" /v:{SERVER} /u:anna /p:secret /cert:ignore +auth-only",
        logged=("libxrdp_process_incoming failed",),
        lines_max=12,
    ),
}
