flavor "small" {
  vcpus = 1
  ram   = 512
  disk  = 1
}
flavor "diskless" {
  vcpus = 1
  ram   = 512
}
image "linux" { source = "/linux.qcow2" }
image "dvd" {
  source  = "/dvd.iso"
  min_ram = 1024
}
image "uefi" {
  source     = "/uefi.iso"
  properties = { hw_firmware_type = "uefi" }
}
instance "mixed_up" {
  flavor       = flavor.small
  image        = image.dvd
  rescue_image = image.dvd
}
instance "values" {
  flavor     = flavor.small
  boot_order = ["disk", "pxe"]
  cdrom { image = image.linux }
}
instance "blank" {
  flavor       = flavor.diskless
  state        = "rescued"
  on_host_loss = "rebuild"
  boot_order   = ["network"]
  properties   = { os_secure_boot = "required" }
  cdrom { image = image.dvd }
}
instance "patches" {
  flavor = flavor.small
  image  = image.linux
  xml_patch { remove = "/domain/devices/disk[1]" }
  xml_patch { remove = "devices/rng" }
  xml_patch {
    add = "/domain/devices"
    xml = "<sound model='ich9'>"
  }
}
instance "paths" {
  flavor = flavor.small
  state  = "shelved"
  xml_patch {
    add = "/domain/devices"
    xml = "<tpm><backend type='emulator'/></tpm><hostdev/>"
  }
  xml_patch { remove = "/domain/devices/emulator" }
}
