package docs

import (
	"testing"

	"github.com/novaplan/novaplan/internal/test/tooltest"
)

// exports makes the files that docs/moving-in/importing.md has people fetch from other products.
const exports = `mkdir -p imported/wiki made && cd made
qemu-img create -q -f raw disk 4M && echo boot | dd of=disk conv=notrunc status=none
qemu-img convert -f raw -O vmdk -o subformat=monolithicFlat disk wiki.vmdk && mv wiki*.vmdk ../imported/wiki
printf '%s\n' 'memSize = "1024"' 'sata0:0.present = "TRUE"' 'sata0:0.fileName = "wiki.vmdk"' \
  'ethernet0.present = "TRUE"' 'ethernet0.networkName = "VM Network"' > ../imported/wiki/wiki.vmx
for n in 1 2; do qemu-img convert -f raw -O vmdk -o subformat=streamOptimized disk erp-disk$n.vmdk; done
echo '<Envelope><References><File id="1" href="erp-disk1.vmdk"/><File id="2" href="erp-disk2.vmdk"/></References>
<DiskSection><Disk diskId="a" fileRef="1"/><Disk diskId="b" fileRef="2"/></DiskSection>
<VirtualSystem id="erp"><VirtualHardwareSection><Config key="firmware" value="efi"/>
<Item><ResourceType>3</ResourceType><VirtualQuantity>2</VirtualQuantity></Item>
<Item><ResourceType>4</ResourceType><VirtualQuantity>4096</VirtualQuantity></Item>
<Item><ResourceType>10</ResourceType><Connection>VM Network</Connection></Item>
</VirtualHardwareSection></VirtualSystem></Envelope>' > erp.ovf
tar -cf ../imported/erp.ova erp.ovf erp-disk?.vmdk
cd ../imported`

func TestImportingGuide(t *testing.T) {
	tooltest.Need(t, "qemu-img")
	runGuide(t, textBefore(t, "docs/moving-in/importing.md", "### Import from Proxmox"), 3, exports)
}
