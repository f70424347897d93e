<?xml version="1.0" encoding="UTF-8"?>
<!-- Only the class path is taken from here. -->
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>tidemq</groupId><artifactId>streams</artifactId><version>1</version><packaging>pom</packaging>
  <dependencies>
    <dependency><groupId>org.apache.rocketmq</groupId><artifactId>rocketmq-streams</artifactId><version>1.1.1</version></dependency>
  </dependencies>
</project>
