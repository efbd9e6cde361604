# A project's own network with a server and a volume, for Ansible. The login comes from OS_CLOUD or the OS_* variables.
- hosts: localhost
  gather_facts: false
  tasks:
    - openstack.cloud.keypair:
        name: deploy
        public_key: ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA replace-me
    - openstack.cloud.network: {name: back}
    - openstack.cloud.subnet: {name: back, network_name: back, cidr: 192.168.199.0/24, dns_nameservers: [192.168.199.2]}
    - openstack.cloud.security_group: {name: ssh, description: SSH from anywhere}
    - openstack.cloud.security_group_rule:
        {security_group: ssh, protocol: tcp, port_range_min: 22, port_range_max: 22, remote_ip_prefix: 0.0.0.0/0}
    - openstack.cloud.server:
        name: web
        image: debian
        flavor: m1.tiny
        key_name: deploy
        network: back
        security_groups: [default, ssh]
        metadata: {role: web}
        auto_ip: false # There are no floating addresses.
    - openstack.cloud.volume: {name: data, size: 1}
    - openstack.cloud.server_volume: {server: web, volume: data}
