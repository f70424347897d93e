<?xml version="1.0" encoding="UTF-8"?>
<!-- Apache RocketMQ's servers: the peer of the benchmarks, and the source in the mirror's tests. Only class paths are taken from here. -->
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>tidemq</groupId>
  <artifactId>peer</artifactId>
  <version>1</version>
  <packaging>pom</packaging>
  <properties><apache.version>5.5.1</apache.version></properties>
  <dependencies>
    <dependency><groupId>org.apache.rocketmq</groupId><artifactId>rocketmq-namesrv</artifactId><version>${apache.version}</version></dependency>
    <dependency><groupId>org.apache.rocketmq</groupId><artifactId>rocketmq-broker</artifactId><version>${apache.version}</version></dependency>
    <dependency><groupId>org.apache.rocketmq</groupId><artifactId>rocketmq-tools</artifactId><version>${apache.version}</version></dependency>
  </dependencies>
  <profiles>
    <profile> <!-- The benchmarks also need the gRPC proxy, which version 4 does not have. -->
      <id>proxy</id>
      <activation><activeByDefault>true</activeByDefault></activation>
      <dependencies>
        <dependency><groupId>org.apache.rocketmq</groupId><artifactId>rocketmq-proxy</artifactId><version>${apache.version}</version></dependency>
        <dependency><groupId>org.apache.rocketmq</groupId><artifactId>rocketmq-controller</artifactId><version>${apache.version}</version></dependency>
      </dependencies>
    </profile>
  </profiles>
</project>
