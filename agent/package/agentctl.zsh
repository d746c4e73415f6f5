#compdef agentctl
# Shell completion. agentctl lists the candidates: subcommands, options and names from its agent.
local -a found
found=("${(@f)$("${words[1]}" complete "${(@)words[2,CURRENT]}" 2>/dev/null)}")
if [[ ${found[1]} == :files ]]; then
  _files
else
  compadd -- ${found:#}
fi
