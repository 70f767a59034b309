# A plan inside of a plan, carried out once for each guest and once more for the host.
#
#   crane run examples/invitations.yaml
name: invitations
final_goal: Everybody is invited, and the host knows
input: { host: anna, guests: [ben, carla, dora] }
plans:
  notify:
    input: { to: "", text: "" }
    steps:
      - id: address
        tool: echo
        input: { mail: "${input.to}@example.com" }
      - id: send
        tool: echo
        input: { to: "${steps.address.output.mail}", text: "${input.text}" }
steps:
  - id: guests
    for_each: "${input.guests}"
    plan: notify
    input: { to: "${item}", text: "${input.host} invites you" }
  - id: host
    plan: notify
    depends_on: [guests]
    input: { to: "${input.host}", text: "${input.guests | length} invitations are out" }
output:
  guests: "${steps.guests.output | map(attribute='to') | list}"
  host: "${steps.host.output.text}"
