package platform

import (
	"testing"

	"golang.org/x/sys/windows"
)

// share lets everybody read a file.
func share(t *testing.T, path string) {
	sd, err := windows.SecurityDescriptorFromString("D:(A;;FA;;;WD)")
	check(t, err)
	list, _, err := sd.DACL()
	check(t, err)
	const what = windows.DACL_SECURITY_INFORMATION | windows.PROTECTED_DACL_SECURITY_INFORMATION
	check(t, windows.SetNamedSecurityInfo(path, windows.SE_FILE_OBJECT, what, nil, nil, list, nil))
}

func TestRooted(t *testing.T) {
	for path, want := range map[string]bool{
		`C:\images`: true, `C:/images`: true, `\\server\share\a`: true, `/srv/images`: true,
		`images\a`: false, ``: false,
	} {
		if Rooted(path) != want {
			t.Errorf("%q: want %v", path, want)
		}
	}
}
