package spec

import "testing"

func TestFormatOfName(t *testing.T) {
	for source, want := range map[string][2]string{
		"/a/debian.qcow2":                   {"qcow2", ""},
		"/a/noble-server-cloudimg.img":      {"", ""},
		"/a/openwrt.img.gz":                 {"raw", "gz"},
		"/a/WIN.VHDX":                       {"vhdx", ""},
		"/a.vmdk/disk":                      {"", ""},
		"/a/disk.bz2":                       {"", "bz2"},
		"https://h.example/a.ova.zst?x=.gz": {"ova", "zst"},
		"https://h.example/get?f=a.vmdk":    {"", ""},
	} {
		image := Image{Location: source}
		if format, compression := FormatOfName(image.FileName()); [2]string{format, compression} != want {
			t.Errorf("%s: %q and %q, want %q", source, format, compression, want)
		}
	}
}
