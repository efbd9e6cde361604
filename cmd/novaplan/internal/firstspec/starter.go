package firstspec

import (
	"cmp"
	"fmt"
	"path"
	"slices"

	"github.com/novaplan/novaplan/spec"
)

// writeStarter writes the images, and an instance to begin with. Beside guests that are adopted, that instance is only
// a comment, so that the first plan makes nothing.
func (w *writer) writeStarter(choices Choices, enabled bool) (images, starter *text) {
	images, starter = &text{}, &text{}
	all := w.findImages(choices)
	if choices.Image != "" {
		all = slices.Insert(all, 0, chosenImage(choices.Image))
	}
	first := slices.IndexFunc(all, func(im image) bool { return im.usable })
	if first < 0 {
		all, first = append(all, debian(w.fleet.Hosts[0].Info.Arch)), len(all)
		all[first].usable = enabled
	}
	var boots spec.Address
	for i, im := range all {
		if address := w.writeImage(images, im, enabled && i == first); i == first {
			boots = cmp.Or(address, "image.debian-13")
		}
	}
	address := w.labels.take("instance", "first")
	blocks := w.starterBlocks(address, boots, choices, all[first].isSmall)
	if !enabled {
		starter.comment("A new instance would be written like this:")
		starter.disabled(blocks)
		return images, starter
	}
	w.Created = address
	if choices.PublicKey == "" {
		w.Warnings = append(w.Warnings, "~/.ssh has no public key, so nobody can log in to "+string(address)+
			". Make one with ssh-keygen, and see the comment in instances.np.hcl before you apply.")
	}
	starter.WriteString(blocks)
	return images, starter
}

const agentUserData = `user_data = <<-EOT
    #cloud-config
    packages: [qemu-guest-agent]
    runcmd: [systemctl start qemu-guest-agent]
  EOT`

func chosenImage(source string) image {
	return image{name: path.Base(source), source: source, usable: true, origin: "The image that init was given."}
}

func (w *writer) starterBlocks(address, image spec.Address, choices Choices, hasSmallImage bool) string {
	var t text
	keypair := `# keypair = keypair.me`
	if choices.PublicKey != "" {
		keypair = "keypair = keypair.me"
		t.linef("keypair \"me\" {%s\npublic_key = %s\n}\n", remark("from "+choices.KeyFile), quote(choices.PublicKey))
	} else {
		t.linef("# To log in, put your public key here, and enable this line and the keypair below.")
		t.linef("# keypair \"me\" { public_key = \"ssh-ed25519 ...\" }\n")
	}
	t.linef("%s\nvcpus = 1\nram = \"1GiB\"", header(address))
	if hasSmallImage {
		t.linef(`disk = "10GiB"`)
	} else {
		t.linef(`# disk = "20GiB" # without it, as large as the image`)
	}
	t.linef("image = %s", image)
	if pools := w.spec.Pools; len(pools) > 1 {
		t.linef("pool = %s", w.usualPool())
	}
	t.linef("%s", keypair)
	t.linef("autostart = true%s", remark("starts whenever its host boots"))
	if networks := w.spec.Networks; len(networks) > 0 {
		// libvirt's networks have a DHCP server, which a bridge may lack.
		i := slices.IndexFunc(networks, func(n spec.Network) bool { return n.LibvirtNetwork != "" })
		t.linef("nic { network = %s }", networks[max(i, 0)].Address)
		if i < 0 && networks[0].CIDR == "" {
			t.linef("\n# The agent tells novaplan which address your DHCP server has given the guest.")
			t.linef("%s", agentUserData)
		}
	}
	t.linef("}")
	return t.String()
}

// usualPool returns the pool that has the disks of the most guests, or else libvirt's usual one.
func (w *writer) usualPool() spec.Address {
	rank := func(p spec.Pool) int {
		guests := 2 * len(w.fleet.FolderOf(path.Join(p.Path, "disk")).Guests)
		if p.Path == libvirtImages {
			guests++
		}
		return guests
	}
	return slices.MaxFunc(w.spec.Pools, func(a, b spec.Pool) int { return cmp.Compare(rank(a), rank(b)) }).Address
}

const simulatedHosts = `# Three simulated hosts. All of novaplan can be tried on them, but no guest really boots.
# For real hosts, run novaplan init -from HOST,HOST in another folder.
%s
pool "vms" {
  path   = "/srv/vms"
  shared = true
}

network "lan" {
  bridge  = "br0"
  cidr    = "10.20.0.0/24"
  gateway = "10.20.0.1"
}

image "debian" {
  source = %s # never fetched in a simulation
}
`

const simulatedHost = `
host "kvm%d" {
  uri  = "sim://kvm%[1]d"
  mode = "active" # "drain" moves its guests away
}
`

const simulatedInstances = `flavor "small" {
  vcpus = 2
  ram   = "4GiB"
  disk  = "20GiB"
}

instance "web" {
  count  = 3
  flavor = flavor.small
  image  = image.debian
  nic { network = network.lan }
}
`

// Simulated returns the files of a new folder whose hosts are simulated. Appliances take the place of the example.
func Simulated(appliances Appliances) (*Draft, error) {
	hosts := fmt.Sprintf(simulatedHost, 1) + fmt.Sprintf(simulatedHost, 2) + fmt.Sprintf(simulatedHost, 3)
	fleet := File{"hosts.np.hcl", fmt.Appendf(nil, simulatedHosts, hosts, quote(debian("").source))}
	if len(appliances.Machines) == 0 {
		example := File{"instances.np.hcl", []byte(simulatedInstances)}
		return &Draft{Created: "instance.web", Files: []File{fleet, example}}, nil
	}
	lan := spec.Network{Address: "network.lan", Name: "lan", Bridge: "br0", CIDR: "10.20.0.0/24"}
	known := &spec.Spec{Hosts: []spec.Host{{URI: "sim://kvm1"}}, Networks: []spec.Network{lan}}
	folder := Folder{Spec: known, File: "instances.np.hcl"}
	d, err := AddAppliances(folder, appliances)
	d.Files = slices.Insert(d.Files, 0, fleet)
	return d, err
}
