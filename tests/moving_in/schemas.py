"""Databases with the features that a copy can lose, and what their application sees of them."""

from pvesim.real.machine import Machine
from tests.moving_in.old_server import psql

_MARIADB = """
CREATE USER app@localhost IDENTIFIED BY 'secret';
CREATE DATABASE lis CHARACTER SET latin2;
CREATE DATABASE billing;
GRANT ALL ON billing.* TO app@localhost;
USE lis;
CREATE SEQUENCE numbers;
CREATE TABLE sample (id INT DEFAULT nextval(numbers), n INT) ENGINE=MyISAM;
INSERT INTO sample (n) SELECT seq FROM seq_1_to_9;
CREATE TABLE result (value FLOAT) DATA DIRECTORY='/mnt/data/innodb' SELECT 1234567 AS value;
CREATE TABLE diagnosis (code INT) WITH SYSTEM VERSIONING;
INSERT INTO diagnosis VALUES (1);
UPDATE diagnosis SET code = 2;
GRANT SELECT ON sample TO app@localhost;
GRANT SELECT ON result TO app@localhost;
GRANT SELECT ON diagnosis TO app@localhost;
CREATE DEFINER=app@localhost VIEW billing.samples AS SELECT id FROM lis.sample;
CREATE DEFINER=app@localhost VIEW billing.all_samples AS SELECT count(*) AS n FROM billing.samples;
INSERT INTO mysql.time_zone VALUES (1, 'N');
INSERT INTO mysql.time_zone_name VALUES ('Asia/Jakarta', 1);
INSERT INTO mysql.time_zone_transition_type VALUES (1, 0, 25200, 0, 'WIB');
CREATE SERVER lab FOREIGN DATA WRAPPER mysql OPTIONS (HOST 'localhost');
GRANT SELECT ON mysql.servers TO app@localhost;
"""
_OF_MARIADB = """
SELECT n, @@character_set_database FROM billing.all_samples;
SELECT CAST(value AS INT) FROM result;
SELECT group_concat(code ORDER BY code) FROM diagnosis FOR SYSTEM_TIME ALL;
SELECT time(convert_tz('2026-01-01', '+00:00', 'Asia/Jakarta'));
SELECT server_name FROM mysql.servers;
"""
IN_MARIADB = "9\tlatin2\n1234567\n1,2\n07:00:00\nlab\n"

_POSTGRESQL = """
CREATE ROLE app LOGIN;
CREATE TABLESPACE scans OWNER app LOCATION '/mnt/data/pg';
CREATE DATABASE "dbname=x y" OWNER app;
CREATE DATABASE simrs OWNER app;
ALTER DATABASE simrs SET timezone = 'Asia/Jakarta';
\\connect simrs app
CREATE TABLE scan TABLESPACE scans AS SELECT generate_series(1, 5);
CREATE UNLOGGED TABLE queue AS SELECT 1234567::real AS value;
"""
_OF_POSTGRESQL = """
\\connect simrs app
SELECT count(*), current_setting('timezone'), (SELECT value::int FROM queue) FROM scan;
SELECT tablespace FROM pg_tables WHERE tablename = 'scan';
SELECT datname FROM pg_database WHERE datdba = 'app'::regrole ORDER BY 1;
"""
IN_POSTGRESQL = "5|Asia/Jakarta|1234567\nscans\ndbname=x y\nsimrs\n"


def fill_mariadb(machine: Machine) -> None:
    machine.sh("install -d -o mysql /mnt/data/innodb; mariadb", stdin=_MARIADB.encode())


def seen_in_mariadb(machine: Machine) -> str:
    return machine.sh("mariadb -uapp -psecret -N lis", stdin=_OF_MARIADB.encode())


def fill_postgresql(machine: Machine) -> None:
    machine.sh("install -d -o postgres /mnt/data/pg")
    psql(machine, _POSTGRESQL)


def seen_in_postgresql(machine: Machine) -> str:
    return psql(machine, _OF_POSTGRESQL)
