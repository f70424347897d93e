<?xml version="1.0" encoding="UTF-8"?>
<!-- Apache's admin client of the classic protocol, unchanged: only its class path is taken from here. -->
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>tidemq</groupId>
  <artifactId>admin</artifactId>
  <version>1</version>
  <packaging>pom</packaging>
  <dependencies>
    <dependency>
      <groupId>org.apache.rocketmq</groupId>
      <artifactId>rocketmq-tools</artifactId>
      <version>5.5.1</version>
      <exclusions> <!-- the broker's store, of 60 MB -->
        <exclusion><groupId>*</groupId><artifactId>rocketmq-rocksdb</artifactId></exclusion>
        <exclusion><groupId>*</groupId><artifactId>rocksdbjni</artifactId></exclusion>
      </exclusions>
    </dependency>
  </dependencies>
</project>
