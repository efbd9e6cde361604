// Package guestaddr remembers the IP addresses that libvirt reports for guests, and prefers an agent's answer to the
// host's leases and ARP table. Start with Table.
package guestaddr
