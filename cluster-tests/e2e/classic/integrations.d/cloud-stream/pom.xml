<?xml version="1.0" encoding="UTF-8"?>
<!-- Only the class path is taken from here. -->
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>tidemq</groupId><artifactId>cloud-stream</artifactId><version>1</version><packaging>pom</packaging>
  <!-- The starter brings a Spring that cannot read the class files of Java 25. -->
  <properties><maven.compiler.release>21</maven.compiler.release></properties>
  <dependencies>
    <dependency><groupId>com.alibaba.cloud</groupId><artifactId>spring-cloud-starter-stream-rocketmq</artifactId><version>2023.0.3.3</version></dependency>
  </dependencies>
</project>
