<?xml version="1.0" encoding="UTF-8"?>
<!-- Square's Wire, with which Confluent's Java client parses the Protobuf schemas that a registry serves. -->
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>kserver</groupId>
  <artifactId>interop-wire</artifactId>
  <version>1</version>
  <dependencies>
    <dependency><groupId>com.squareup.wire</groupId><artifactId>wire-schema-jvm</artifactId><version>6.4.5</version></dependency>
  </dependencies>
  <build>
    <plugins>
      <plugin><groupId>org.apache.maven.plugins</groupId><artifactId>maven-dependency-plugin</artifactId><version>3.6.1</version></plugin>
    </plugins>
  </build>
</project>
