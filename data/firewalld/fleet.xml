<?xml version="1.0" encoding="utf-8"?>
<service>
  <short>fleet</short>
  <description>The cluster port of fleetd, and the dynamic ports of units. Allow them only for the machines of the cluster.</description>
  <port protocol="tcp" port="7390"/>
  <port protocol="tcp" port="20000-29999"/>
  <port protocol="udp" port="20000-29999"/>
</service>
