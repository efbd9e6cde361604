// Package backend assembles the hypervisor driver and the image store that a controller acts through, for real or
// simulated hosts. Begin with Open and OpenReadOnly.
package backend
