// Package xmlpatch edits an XML document by path and keeps all its other bytes. It also has the rules for edits of a
// libvirt domain, which the language and the drivers share. It is pure.
//
// Edits and paths follow RFC 5261 in a small form. A path begins at the root, and must select exactly one element:
//
//	/domain/devices/video                    by name, with the prefix that the document uses
//	/domain/devices/input[2]                 the second of that name
//	/domain/devices/graphics[@type='vnc']    by an attribute
//	/domain/devices/disk[serial='root']      by the text of a child
//	/domain/devices/disk[target/@dev='vda']  by an attribute of a child
//	/domain/clock/@offset                    an attribute, for Set and Remove
package xmlpatch
