package foundxml

import (
	"fmt"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/internal/lazy"
	"github.com/novaplan/novaplan/internal/xmlpatch"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/domainxml"
)

func platform(name string) hypervisor.Manager {
	return hypervisor.Manager{
		Name: name, Forbids: true, Advice: "export its disks from " + name + ", and use them as an image",
	}
}

// marks are the beginnings of the namespaces that tools write into <metadata>. Those without a manager only take notes.
var marks = []struct {
	prefix  string
	manager hypervisor.Manager
}{
	{domainxml.NovaNamespace, nova},
	{"http://ovirt.org/vm/", platform("oVirt")},
	{"http://kubevirt.io", platform("KubeVirt")},
	{"http://opennebula.org/xmlns/libvirt/", platform("OpenNebula")},
	{"http://github.com/dmacvicar/terraform-provider-libvirt", terraform},
	{"https://github.com/dmacvicar/terraform-provider-libvirt", terraform},
	{"kvirt", hypervisor.Manager{Name: "kcli", Advice: "take it out of kcli's plans, which can still delete it"}},
	{prefix: cockpit},
	{prefix: "http://libosinfo.org/xmlns/libvirt/domain/"},
	{prefix: "https://wiki.gnome.org/Apps/Boxes"},
	{prefix: domainxml.Namespace},
}

const cockpit = "https://github.com/cockpit-project/"

var terraform = hypervisor.Manager{
	Name:   "Terraform",
	Advice: "run `terraform state rm` for it and its volumes, or Terraform's next run may change or delete them",
}

// CloudStack leaves no mark but its names.
var cloudStackName = lazy.Regexp(`^(i-\d+|[rsv])-\d+-VM$`)

func findManagers(root *xmlpatch.Element) []hypervisor.Manager {
	var found []hypervisor.Manager
	add := func(m hypervisor.Manager) {
		if m.Name != "" && !slices.Contains(found, m) {
			found = append(found, m)
		}
	}
	for _, mark := range root.Child("metadata").Children() {
		add(managerOf(mark))
	}
	switch name := root.Child("name").Text(); {
	case cloudStackName().MatchString(name):
		add(platform("CloudStack"))
	case hypervisor.IsNovaName(name):
		add(nova)
	case strings.Contains(root.Child("description").Text(), "Vagrantfile"):
		add(hypervisor.Manager{
			Name: "Vagrant", Advice: "delete its folder in .vagrant/machines, or `vagrant destroy` can still delete it",
		})
	}
	return found
}

// managerOf returns the tool that wrote a child of <metadata>, or the zero value if that tool doesn't mind.
func managerOf(mark *xmlpatch.Element) hypervisor.Manager {
	space := mark.Space
	if strings.HasPrefix(space, cockpit) && mark.Child("*:has_install_phase").Text() == "true" {
		return hypervisor.Manager{Name: "Cockpit", Forbids: true, Advice: "finish its installation in Cockpit first"}
	}
	for _, known := range marks {
		if strings.HasPrefix(space, known.prefix) {
			return known.manager
		}
	}
	return hypervisor.Manager{
		Name:   fmt.Sprintf("the tool that writes %q", space),
		Advice: "make sure that it no longer starts, changes or deletes this domain",
	}
}
