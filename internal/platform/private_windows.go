package platform

import (
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"unsafe"

	"golang.org/x/sys/windows"
)

// currentUser returns the security identifier of the user who runs this process.
func currentUser() (*windows.SID, error) {
	user, err := windows.GetCurrentProcessToken().GetTokenUser()
	if err != nil {
		return nil, err
	}
	return user.User.Sid, nil
}

// privateAccess stands for the modes 0600 and 0700, which Windows ignores: nothing is inherited from the folder above,
// and only this user, the system and administrators have access.
func privateAccess() (*windows.SecurityAttributes, error) {
	user, err := currentUser()
	if err != nil {
		return nil, err
	}
	sd, err := windows.SecurityDescriptorFromString(
		fmt.Sprintf("O:%[1]sD:P(A;OICI;FA;;;%[1]s)(A;OICI;FA;;;SY)(A;OICI;FA;;;BA)", user))
	sa := &windows.SecurityAttributes{SecurityDescriptor: sd}
	sa.Length = uint32(unsafe.Sizeof(*sa))
	return sa, err
}

// CreatePrivate is os.CreateTemp for a file that only this user can read, whatever folder it is in.
func CreatePrivate(dir, pattern string) (*os.File, error) {
	return createPrivate(dir, pattern, windows.FILE_ATTRIBUTE_NORMAL)
}

// CreateSpool is CreatePrivate for a file that is gone once it is closed.
func CreateSpool(dir, pattern string) (*os.File, error) {
	return createPrivate(dir, pattern, windows.FILE_FLAG_DELETE_ON_CLOSE)
}

func createPrivate(dir, pattern string, flags uint32) (*os.File, error) {
	sa, err := privateAccess()
	if err != nil {
		return nil, err
	}
	if dir == "" {
		dir = os.TempDir()
	}
	prefix, suffix, _ := strings.Cut(pattern, "*")
	return createFile(filepath.Join(dir, prefix+rand.Text()+suffix), readWrite, windows.CREATE_NEW, flags, sa)
}

// MkdirPrivate is like os.MkdirAll, but new folders are accessible only to this user. Existing ones are unchanged.
func MkdirPrivate(path string) error {
	path = filepath.Clean(path)
	if _, err := os.Stat(path); err == nil || filepath.Dir(path) == path {
		return os.MkdirAll(path, 0o700) // MkdirAll reports a file in the way or a missing drive.
	}
	if err := MkdirPrivate(filepath.Dir(path)); err != nil {
		return err
	}
	sa, err := privateAccess()
	if err != nil {
		return err
	}
	name, err := windows.UTF16PtrFromString(path)
	if err == nil {
		err = windows.CreateDirectory(name, sa)
	}
	if err != nil && !errors.Is(err, fs.ErrExist) {
		return &fs.PathError{Op: "mkdir", Path: path, Err: err}
	}
	return nil
}

// Exposed reports whether every user of the machine may read a file, with advice for its owner. Windows has no modes,
// and individual users in the ACL are assumed to be intended.
func Exposed(path string, _ fs.FileInfo, _ fs.FileMode) (advice string, exposed bool) {
	advice = `move it into your profile, or remove Everyone, Users and Authenticated Users under Properties, Security`
	list, err := accessList(path)
	if err != nil || list == nil { // Without an ACL, as on a FAT drive, access is unrestricted.
		return advice, true
	}
	crowds := []windows.WELL_KNOWN_SID_TYPE{
		windows.WinWorldSid, windows.WinBuiltinUsersSid, windows.WinAuthenticatedUserSid,
		windows.WinInteractiveSid, windows.WinBuiltinGuestsSid, windows.WinAccountDomainUsersSid,
	}
	const read = windows.FILE_READ_DATA | windows.GENERIC_READ | windows.GENERIC_ALL
	for i := range uint32(list.AceCount) {
		var entry *windows.ACCESS_ALLOWED_ACE
		if windows.GetAce(list, i, &entry) != nil || entry.Header.AceType != windows.ACCESS_ALLOWED_ACE_TYPE {
			continue
		}
		who := (*windows.SID)(unsafe.Pointer(&entry.SidStart))
		if entry.Mask&read != 0 && slices.ContainsFunc(crowds, who.IsWellKnown) {
			return advice, true
		}
	}
	return advice, false
}

func accessList(path string) (*windows.ACL, error) {
	sd, err := windows.GetNamedSecurityInfo(path, windows.SE_FILE_OBJECT, windows.DACL_SECURITY_INFORMATION)
	if err != nil || sd == nil {
		return nil, err
	}
	list, _, err := sd.DACL()
	return list, err
}

// CopyAccess gives a file the access list of the one at a path.
func CopyAccess(f *os.File, from string) error {
	list, err := accessList(from)
	if err != nil {
		return err
	}
	const what = windows.DACL_SECURITY_INFORMATION | windows.PROTECTED_DACL_SECURITY_INFORMATION
	return windows.SetNamedSecurityInfo(f.Name(), windows.SE_FILE_OBJECT, what, nil, nil, list, nil)
}
