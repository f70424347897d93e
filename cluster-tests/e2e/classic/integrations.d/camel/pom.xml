<?xml version="1.0" encoding="UTF-8"?>
<!-- Only the class path is taken from here. -->
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>tidemq</groupId><artifactId>camel</artifactId><version>1</version><packaging>pom</packaging>
  <dependencies>
    <dependency><groupId>org.apache.camel</groupId><artifactId>camel-core</artifactId><version>4.17.0</version></dependency>
    <dependency><groupId>org.apache.camel</groupId><artifactId>camel-rocketmq</artifactId><version>4.17.0</version></dependency>
  </dependencies>
</project>
