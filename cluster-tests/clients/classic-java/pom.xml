<?xml version="1.0" encoding="UTF-8"?>
<!-- Apache's classic Java software, unchanged. Only class paths are taken from here: see classic_jars in cluster-tests/lib/classic.sh. -->
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>tidemq</groupId>
  <artifactId>classic</artifactId>
  <version>1</version>
  <packaging>pom</packaging>
  <dependencies>
    <dependency>
      <groupId>org.apache.rocketmq</groupId>
      <artifactId>rocketmq-${classic.artifact}</artifactId>
      <version>${classic.version}</version>
      <exclusions> <!-- Only a broker needs this store, which has 60 MB. -->
        <exclusion><groupId>*</groupId><artifactId>rocketmq-rocksdb</artifactId></exclusion>
        <exclusion><groupId>*</groupId><artifactId>rocksdbjni</artifactId></exclusion>
      </exclusions>
    </dependency>
  </dependencies>
  <profiles>
    <profile> <!-- The clients 4.x sign their requests with a separate library. -->
      <id>client-4</id>
      <dependencies>
        <dependency>
          <groupId>org.apache.rocketmq</groupId>
          <artifactId>rocketmq-acl</artifactId>
          <version>${classic.version}</version>
        </dependency>
      </dependencies>
    </profile>
  </profiles>
</project>
