// Package tempest runs OpenStack's acceptance suite against a cluster of three servers. It has only tests.
package tempest
