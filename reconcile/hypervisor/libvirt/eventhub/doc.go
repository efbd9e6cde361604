// Package eventhub translates libvirt's events and distributes them to subscribers. Start with Hub.
package eventhub
