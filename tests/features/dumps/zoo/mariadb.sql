-- Two databases of an application, with everything that makes a restore hard.
SET NAMES utf8mb4;
CREATE USER app@localhost IDENTIFIED BY 'secret';
CREATE USER `o'clerk`@'10.%' IDENTIFIED BY 'other';
CREATE USER reports@localhost;
CREATE ROLE nurse, ward;
CREATE DATABASE billing CHARACTER SET utf8mb4 COMMENT 'Bills, and who''s to pay';
CREATE DATABASE his_main CHARACTER SET latin1;
GRANT ALL ON his_main.* TO app@localhost;
GRANT ALL ON billing.* TO app@localhost;

USE his_main;
CREATE SEQUENCE numbers START WITH 100 NOCACHE;
CREATE TABLE patients (
  id int PRIMARY KEY DEFAULT nextval(numbers), name varchar(50), temperature float,
  initial char(1) AS (left(name, 1)) VIRTUAL, secret int INVISIBLE DEFAULT 7
);
CREATE TABLE visits (id int AUTO_INCREMENT PRIMARY KEY, patient int REFERENCES patients (id));
CREATE TABLE payments (visit int PRIMARY KEY);
CREATE TABLE audit (note text);
CREATE TRIGGER his_main.noted AFTER INSERT
  ON his_main.patients
  FOR EACH ROW INSERT INTO audit VALUES (NEW.name);
ALTER DATABASE his_main CHARACTER SET utf8mb4;
INSERT INTO patients (name, temperature) VALUES ('Ani', 36.6), ('José', NULL);

CREATE TABLE kinds (
  a bit(9), b decimal(30, 10), c double, d timestamp(6) NULL, e date, f enum('x', 'y'), g set('x', 'y'),
  h json, i point, j inet6, k varbinary(9), l text CHARACTER SET latin1, m text, n year, o float(9, 2)
);
INSERT INTO kinds VALUES (
  b'100000001', 1.0000000001, 1e0 / 3, '2026-03-29 02:30:00.000001', '0000-00-00', 'y', 'x,y', '{"a": "\\n"}',
  point(1, 2), '::1', x'00ff0d0a', x'e9ff0d0a', '🩺\r\n''\\', 2026, 1234567.25
), (NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, '', '', '', NULL, NULL);
CREATE TABLE scans (image longblob);
INSERT INTO scans VALUES (repeat(x'00', 9 * 1024 * 1024));
CREATE TABLE doses (id int PRIMARY KEY, mg int) WITH SYSTEM VERSIONING;
CREATE TABLE prices (
  rupiah int, since timestamp(6) AS ROW START, until timestamp(6) AS ROW END,
  PERIOD FOR SYSTEM_TIME (since, until)
) WITH SYSTEM VERSIONING;
INSERT INTO doses VALUES (1, 10), (2, 5);
UPDATE doses SET mg = 20;
INSERT INTO prices (rupiah) VALUES (1);
DELETE FROM prices;
CREATE TABLE codes (code char(3), FULLTEXT (code)) ENGINE=MyISAM;
CREATE TABLE wards (name text) ENGINE=Aria;
CREATE TABLE days (day int) PARTITION BY HASH (day) PARTITIONS 2;
INSERT INTO codes VALUES ('A00');
INSERT INTO wards VALUES ('Melati');
INSERT INTO days VALUES (1), (2);

DELIMITER //
CREATE DEFINER = app@localhost FUNCTION shout(name text) RETURNS text DETERMINISTIC RETURN upper(name)//
CREATE DEFINER = app@localhost PROCEDURE admit(who text) BEGIN
  -- The trigger writes the audit.
  INSERT INTO patients (name) VALUES (who); /* The number is from the sequence. */
END//
DELIMITER ;
CREATE EVENT tidy ON SCHEDULE EVERY 1 DAY STARTS '2036-01-01' DO DELETE FROM his_main.audit;
CREATE DEFINER = app@localhost VIEW b_names AS SELECT id, shout(name) AS name FROM patients;
CREATE DEFINER = app@localhost VIEW a_first AS SELECT min(name) AS name FROM b_names;
CREATE DEFINER = app@localhost VIEW c_last AS SELECT max(name) AS name FROM b_names;

CREATE TABLE billing.bills (patient int, FOREIGN KEY (patient) REFERENCES his_main.patients (id));
INSERT INTO billing.bills VALUES (100);
GRANT SELECT ON billing.bills TO reports@localhost;
CREATE DEFINER = reports@localhost VIEW billing.counted AS SELECT count(*) AS bills FROM billing.bills;
CREATE DEFINER = app@localhost VIEW billing.debtors AS
  SELECT name FROM billing.bills JOIN his_main.b_names ON id = patient;
CREATE DEFINER = app@localhost VIEW owing AS SELECT name FROM patients JOIN billing.bills ON id = patient;

GRANT SELECT (name) ON patients TO nurse;
GRANT SELECT ON a_first TO nurse;
GRANT nurse TO ward;
GRANT ward TO `o'clerk`@'10.%';
SET DEFAULT ROLE ward FOR `o'clerk`@'10.%';
GRANT EXECUTE ON PROCEDURE admit TO `o'clerk`@'10.%';
GRANT SELECT ON codes TO PUBLIC;
CREATE TABLE dropped (a int);
GRANT SELECT ON dropped TO reports@localhost;
DROP TABLE dropped;
