<?xml version="1.0" encoding="UTF-8"?>
<!-- Only the class path is taken from here. -->
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>tidemq</groupId><artifactId>ons</artifactId><version>1</version><packaging>pom</packaging>
  <dependencies>
    <dependency><groupId>com.aliyun.openservices</groupId><artifactId>ons-client</artifactId><version>1.8.8.8.Final</version></dependency>
  </dependencies>
</project>
