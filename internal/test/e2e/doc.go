// Package e2e tests novaplan end to end on real libvirt hosts with guests that boot. Its tests build the program, run
// it as a user would, and inspect the hosts and the guests' serial ports. Begin with newFleet in fleet_test.go.
//
// Each test has its own lab of three fresh hosts (package labtest). The tests mostly wait for guests to boot and
// migrate, so they run in parallel, one per core. They need root and the build tag lab:
//
//	go test -tags lab ./internal/test/e2e
package e2e
