#!/bin/bash
# Start and stop the programs of units, for developers without root: only root can boot systemd.
[ "${0##*/}" = systemctl ] || exec tail -n 10 /run/qlop.log
name=${*: -1}
name=${name%.service}

is_running() { ! flock --nonblock "/run/$name.lock" true; }

stop() {
    ! is_running || kill "$(cat "/run/$name.pid")"
    flock "/run/$name.lock" true
}

start() {
    is_running && return
    mkdir -p "/run/$name" "/var/lib/$name"
    program=$(sed -n 's/^ExecStart=//p' "/usr/lib/systemd/system/$name.service")
    (
        flock 9
        setsid sh -c "exec $program" </dev/null >"/run/$name.log" 2>&1 &
        echo $! >"/run/$name.pid"
    ) 9>"/run/$name.lock"
    [ "$name" = qlop ] || return 0
    until curl --silent --fail --output /dev/null http://127.0.0.1:9650/readyz; do
        is_running || return
        sleep 0.2
    done
}

case "$*" in
    *qlop-write.socket) ;; # Here the daemon is root, and writes by itself.
    try-restart*) ! is_running || { stop && start; } ;;
    start* | reload-or-restart* | "enable --now"*) start ;;
    stop*) stop ;;
    restart*) stop && start ;;
    is-active* | status*) is_running && echo active ;;
    daemon-reload | reenable*) ;;
    *) echo "systemctl $* needs root" >&2; exit 1 ;;
esac
