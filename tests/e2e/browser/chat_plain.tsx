// The shortest page: the hook with the default transport, which posts all messages, and a resume after each error.
import { useChat } from '@ai-sdk/react'
import { DefaultChatTransport, lastAssistantMessageIsCompleteWithApprovalResponses } from 'ai'
import { type Message, mount, View } from './view'

const pass = await (await fetch('/pass', { method: 'POST' })).json()
const headers = { authorization: `Bearer ${pass.token}` }
const messages = await (await fetch(`${pass.url}/chat/messages`, { headers })).json()

mount(function Page() {
  const chat = useChat<Message>({
    resume: true,
    messages,
    transport: new DefaultChatTransport({ api: `${pass.url}/chat/ai-sdk`, headers }),
    onError: () => void setTimeout(chat.resumeStream, 500),
    sendAutomaticallyWhen: lastAssistantMessageIsCompleteWithApprovalResponses,
  })
  return <View {...chat} />
})
