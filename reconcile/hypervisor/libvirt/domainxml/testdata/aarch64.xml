<domain type="kvm">
  <name>np-small</name>
  <uuid>2f8e7c3a-9d54-4c0e-8a31-7d3c5b1f0a11</uuid>
  <metadata><np:stamp xmlns:np="https://novaplan.dev/xmlns/domain/1" generation="0"/></metadata>
  <memory unit="MiB">64</memory>
  <vcpu placement="static">1</vcpu>
  <os firmware="efi">
    <type arch="aarch64" machine="virt-7.2">hvm</type>
    <firmware>
      <feature enabled="no" name="secure-boot"></feature>
    </firmware>
  </os>
  <features>
    <acpi></acpi>
  </features>
  <cpu mode="host-passthrough"></cpu>
  <clock offset="utc"></clock>
  <on_poweroff>destroy</on_poweroff>
  <on_reboot>restart</on_reboot>
  <on_crash>destroy</on_crash>
  <devices>
    <serial type="pty">
      <log file="/var/log/libvirt/qemu/np-small-serial0.log" append="on"></log>
      <target port="0"></target>
    </serial>
    <console type="pty">
      <target type="serial" port="0"></target>
    </console>
    <channel type="unix">
      <target type="virtio" name="org.qemu.guest_agent.0"></target>
    </channel>
    <input type="tablet" bus="usb"></input>
    <input type="keyboard" bus="usb"></input>
    <graphics type="vnc" autoport="yes">
      <listen type="address" address="127.0.0.1"></listen>
    </graphics>
    <video>
      <model type="virtio"></model>
    </video>
    <memballoon model="virtio">
      <stats period="10"></stats>
    </memballoon>
    <rng model="virtio">
      <backend model="random">/dev/urandom</backend>
    </rng>
    <controller type="usb" model="qemu-xhci"></controller>
    <controller type="pci" index="0" model="pcie-root"></controller>
    <controller type="pci" index="1" model="pcie-root-port"></controller>
    <controller type="pci" index="2" model="pcie-root-port"></controller>
    <controller type="pci" index="3" model="pcie-root-port"></controller>
    <controller type="pci" index="4" model="pcie-root-port"></controller>
    <controller type="pci" index="5" model="pcie-root-port"></controller>
    <controller type="pci" index="6" model="pcie-root-port"></controller>
    <controller type="pci" index="7" model="pcie-root-port"></controller>
    <controller type="pci" index="8" model="pcie-root-port"></controller>
  </devices>
</domain>
