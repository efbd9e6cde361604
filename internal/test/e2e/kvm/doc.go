// Package kvm tests the packaged novaplan on hosts that are whole Debian machines, with KVM, sshd, systemd, AppArmor
// and NFS. `make test-kvm` runs it, and the lab's README says how to run single checks. Begin with TestKVM.
package kvm
