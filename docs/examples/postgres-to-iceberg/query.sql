-- The next line hides the result of CREATE SECRET.
.once /dev/null
CREATE SECRET (
    TYPE s3, KEY_ID 'martlet', SECRET 'example-secret', ENDPOINT '127.0.0.1:8333', URL_STYLE 'path', USE_SSL false
);
FROM iceberg_scan('s3://lake/tables/shop.public.orders') ORDER BY id;
