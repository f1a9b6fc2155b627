CREATE ROLE capture LOGIN REPLICATION PASSWORD 'secret';
CREATE DATABASE shop OWNER capture;
\connect shop
SET ROLE capture;
CREATE TABLE orders (
    id int PRIMARY KEY,
    customer text NOT NULL,
    total numeric(10, 2) NOT NULL,
    status text DEFAULT 'new',
    placed timestamptz NOT NULL DEFAULT now()
);
INSERT INTO orders VALUES
    (1, 'ann', 12.50, 'new', '2026-03-01 09:30:00.123456+00'),
    (2, 'bob', 7.25, 'paid', '2026-03-01 11:00:00+00'),
    (3, 'cyd', 99.00, NULL, '2026-03-02 16:45:00+00');
