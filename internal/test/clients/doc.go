// Package clients tests novaplan with OpenStack's own clients, python-openstackclient and gophercloud, against a
// cluster of three servers. It has only tests.
package clients
