<domain>
  <devices>
    <disk type="file" device="disk"><target dev="vda"/></disk>
    <disk type="block" device="disk"><source dev="/dev/vg/data"/><target dev="vdb"/></disk>
  </devices>
</domain>
