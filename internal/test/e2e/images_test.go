//go:build lab

package e2e

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
)

// another is an image that nothing is ever built from.
const another = `
image "another" {
  source = "another.qcow2"
  precache { pools = [pool.local] }
}
`

// cachesImages caches an image on all hosts before any instance uses it. Once no longer requested, it is evicted to
// meet the pools' limit, while the larger image that backs guests stays.
func (f *fleet) cachesImages() {
	f.t.Helper()
	used := f.cached()
	content := filepath.Join(f.t.TempDir(), "content")
	if err := os.WriteFile(content, slices.Repeat([]byte("another "), 1<<18), 0o600); err != nil {
		f.t.Fatal(err)
	}
	convert := exec.CommandContext(within(f.t), "qemu-img", "convert", "-f", "raw", "-O", "qcow2", content,
		filepath.Join(f.dir, "another.qcow2"))
	if out, err := convert.CombinedOutput(); err != nil {
		f.t.Fatalf("qemu-img: %v: %s", err, out)
	}
	f.write("another.np.hcl", another)
	f.run("plan").ok().says("image.another", "keep ready")
	f.apply()
	both := f.cached()
	for host, images := range both {
		if len(images) != len(used[host])+1 {
			f.t.Errorf("%s had %v and has %v", host, used[host], images)
		}
	}
	f.settled()

	f.edit("another.np.hcl", "  precache { pools = [pool.local] }\n", "")
	f.apply()
	for host, images := range f.cached() {
		if !slices.Equal(images, both[host]) {
			f.t.Errorf("%s had %v and has %v, before their time was over", host, both[host], images)
		}
	}
	f.edit("hosts.np.hcl", "  path = \"/var/lib/libvirt/images\"\n",
		"  path = \"/var/lib/libvirt/images\"\n  image_cache_limit = \"1MiB\"\n")
	f.apply()
	for host, images := range f.cached() {
		if !slices.Equal(images, used[host]) {
			f.t.Errorf("%s has %v, and only %v are in use", host, images, used[host])
		}
	}
}

// cached lists the images in the local pools of the fleet's hosts.
func (f *fleet) cached() map[string][]string {
	f.t.Helper()
	all := map[string][]string{}
	for _, h := range f.status().Hosts {
		entries, err := os.ReadDir(f.lab.Host(h.Name).Local.Outside)
		if err != nil {
			f.t.Fatal(err)
		}
		for _, e := range entries {
			if strings.HasPrefix(e.Name(), "np-image-") && strings.HasSuffix(e.Name(), ".qcow2") {
				all[h.Name] = append(all[h.Name], e.Name())
			}
		}
	}
	return all
}
