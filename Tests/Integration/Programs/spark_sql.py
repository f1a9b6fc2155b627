"""Runs Spark with the REST catalog `lake` at the URL in the first argument.

Each input line is a JSON object. It has either a `statement`, or the `metadata` file of a table to copy to Parquet files
in the directory `output`. Each output line is null or the text of an error.
"""

import glob
import json
import os
import sys

from pyspark.sql import SparkSession

# The JVM inherits the standard output, so the responses use a copy of it.
responses = os.fdopen(os.dup(1), "w", buffering=1)
os.dup2(2, 1)
os.environ |= {"SPARK_LOCAL_IP": "127.0.0.1", "PYSPARK_PYTHON": sys.executable, "TZ": "UTC"}
(jar,) = glob.glob(f"{sys.prefix}/lib/*/site-packages/**/iceberg-spark-runtime-3.5_2.12-*.jar", recursive=True)
settings = {
    "spark.master": "local[1]",
    "spark.ui.enabled": "false",
    "spark.driver.host": "127.0.0.1",
    "spark.driver.extraClassPath": jar,
    "spark.driver.extraJavaOptions": "-XX:TieredStopAtLevel=1 -XX:+UseSerialGC",
    "spark.sql.shuffle.partitions": "1",
    "spark.sql.parquet.outputTimestampType": "TIMESTAMP_MICROS",
    "spark.sql.extensions": "org.apache.iceberg.spark.extensions.IcebergSparkSessionExtensions",
    "spark.sql.catalog.lake": "org.apache.iceberg.spark.SparkCatalog",
    "spark.sql.catalog.lake.type": "rest",
    "spark.sql.catalog.lake.uri": sys.argv[1],
    "spark.sql.catalog.lake.cache-enabled": "false",
    "spark.sql.catalog.default_iceberg": "org.apache.iceberg.spark.SparkCatalog",
    "spark.sql.catalog.default_iceberg.type": "hadoop",
    "spark.sql.catalog.default_iceberg.warehouse": os.getcwd(),
}
spark = SparkSession.builder.config(map=settings).getOrCreate()
for line in sys.stdin:
    request, failure = json.loads(line), None
    try:
        if "statement" in request:
            spark.sql(request["statement"]).collect()
        else:
            spark.read.format("iceberg").load(request["metadata"]).write.parquet(request["output"], mode="overwrite")
    except Exception as error:
        failure = str(error)[:4000]
    print(json.dumps(failure), file=responses)
