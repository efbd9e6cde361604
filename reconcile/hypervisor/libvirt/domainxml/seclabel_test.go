package domainxml

import "testing"

func TestDropGeneratedLabels(t *testing.T) {
	const (
		apparmor = `<seclabel type='dynamic' model='apparmor' relabel='yes'><label>libvirt-1</label></seclabel>`
		selinux  = `<seclabel type='dynamic' model='selinux' relabel='yes'/>`
		static   = `<seclabel type='static' model='selinux'><label>a:b:c</label></seclabel>`
		dac      = `<seclabel type='dynamic' model='dac'/>`
		onNFS    = `<source><seclabel model='selinux' labelskip='yes'/></source>`
		plugged  = `<source><seclabel model='selinux' relabel='no'/></source>`
	)
	for name, c := range map[string]struct{ live, persistent, want string }{
		"AppArmor":             {apparmor + dac, "", dac},
		"SELinux on NFS":       {onNFS + selinux, "", "<source></source>"},
		"asked for":            {selinux, selinux, selinux},
		"asked for, no model":  {selinux, `<seclabel type='dynamic'/>`, selinux},
		"another is asked for": {apparmor + dac, dac, dac},
		"static":               {static, "", static},
		"plugged in by hand":   {plugged, "", plugged},
	} {
		got, err := DropGeneratedLabels("<domain>"+c.live+"</domain>", "<domain>"+c.persistent+"</domain>")
		if err != nil || got != "<domain>"+c.want+"</domain>" {
			t.Errorf("%s: got %s, %v", name, got, err)
		}
	}
}
