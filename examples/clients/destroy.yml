# Removes what create.yml has made.
- hosts: localhost
  gather_facts: false
  tasks:
    - openstack.cloud.server: {name: web, state: absent}
    - openstack.cloud.volume: {name: data, state: absent}
    - openstack.cloud.security_group: {name: ssh, state: absent}
    - openstack.cloud.network: {name: back, state: absent}
    - openstack.cloud.keypair: {name: deploy, state: absent}
