-- A schema of an old application, with what a dump of MySQL easily gets wrong.
SET NAMES utf8mb4;
CREATE USER app@localhost IDENTIFIED BY 'secret';
CREATE DATABASE billing CHARACTER SET utf8mb4 COLLATE utf8mb4_unicode_ci;
CREATE TABLE billing.tariffs (id int PRIMARY KEY);
INSERT INTO billing.tariffs VALUES (1);
CREATE DATABASE his_main CHARACTER SET latin1;
USE his_main;
CREATE TABLE patients (
    id int PRIMARY KEY, name varchar(80), photo blob, weight float, born timestamp NULL,
    twice int AS (id * 2) VIRTUAL, `odd) VALUES (` int, tariff int,
    FOREIGN KEY (tariff) REFERENCES billing.tariffs (id)
);
INSERT INTO patients (id, name, photo, weight, born, tariff) VALUES
    (1, 'René O''Brien),(2', x'00282729ff5c', 70.5, '2001-02-03 04:05:06', 1),
    (2, _latin1 x'e28281908d9dff', NULL, 0.1, NULL, NULL),
    (3, 'ends with \\', '', 0, NULL, NULL),
    (4, '\n-- Dumping data for table `visits`\n(his_main.x', NULL, NULL, NULL, NULL);
CREATE TABLE audit (id int AUTO_INCREMENT PRIMARY KEY, patient int);
CREATE TABLE wards (name char(9)) ENGINE=MyISAM;
INSERT INTO wards VALUES ('Melati');
CREATE TABLE visits (id int AUTO_INCREMENT PRIMARY KEY);
CREATE TABLE payments (id int PRIMARY KEY, FOREIGN KEY (id) REFERENCES visits (id));
CREATE TABLE `lab's (old)` (id int PRIMARY KEY)
    PARTITION BY RANGE (id) (PARTITION low VALUES LESS THAN (10), PARTITION high VALUES LESS THAN MAXVALUE);
INSERT INTO `lab's (old)` VALUES (1), (11);
GRANT ALL ON his_main.* TO app@localhost;
GRANT SELECT ON billing.tariffs TO app@localhost;
DELIMITER ;;
CREATE DEFINER=app@localhost TRIGGER his_main.noted AFTER INSERT ON his_main.patients FOR EACH ROW BEGIN
INSERT INTO `his_main`.`audit` VALUES
(NULL, NEW.id);
END;;
CREATE DEFINER=app@localhost FUNCTION doubled(a int) RETURNS int DETERMINISTIC RETURN a * 2;;
CREATE DEFINER=app@localhost PROCEDURE forget() DELETE FROM his_main.audit;;
DELIMITER ;
CREATE DEFINER=app@localhost VIEW names AS SELECT doubled(id) id, name FROM his_main.patients;
CREATE DEFINER=app@localhost VIEW billed AS SELECT n.name FROM names n JOIN billing.tariffs t;
CREATE DEFINER=app@localhost EVENT nightly ON SCHEDULE EVERY 1 DAY STARTS '2037-01-01' DO CALL his_main.forget();
ALTER DATABASE his_main CHARACTER SET utf8mb4 COLLATE utf8mb4_general_ci;
