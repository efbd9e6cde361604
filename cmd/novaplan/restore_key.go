package main

import (
	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/hcltext"
)

// keyLines give a copy the key that the folder has delivered to its original. The disks may have an earlier one.
func (at restoreTarget) keyLines(b wire.Backup) string {
	for i := range at.Spec.Instances {
		in := &at.Spec.Instances[i]
		if in.Address.Local() != spec.Address(b.Instance).Local() || in.KeypairUser == "" || in.Ignores("keypair") {
			continue
		}
		user := "keypair_user = " + hcltext.Quote(in.KeypairUser) + "\n"
		switch {
		case in.Keypair == "":
			return user
		case in.Keypair.Module() != "":
			return "# To replace a key that the disks still have, write a keypair and: " + user
		}
		return "keypair = " + hcltext.Reference(in.Keypair) + "\n" + user
	}
	return ""
}
